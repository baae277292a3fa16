module(COLD change codec etcd kafka mqtt owners/grants pages rabbitmq restore roles
       DEPS base wire core/catalogue)
